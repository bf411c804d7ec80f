// Applies or deletes the objects on standard input as a Flux Kustomization does, with Flux's own library.
//
//	flux apply|delete < manifest.yaml
package main

import (
	"context"
	"log"
	"os"

	"github.com/fluxcd/pkg/ssa"
	"github.com/fluxcd/pkg/ssa/utils"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/config"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	objects, err := utils.ReadObjects(os.Stdin)
	check(err)
	cluster, err := client.New(config.GetConfigOrDie(), client.Options{})
	check(err)
	owner := ssa.Owner{Field: "kustomize-controller", Group: "kustomize.toolkit.fluxcd.io"}
	manager := ssa.NewResourceManager(cluster, nil, owner)

	if os.Args[1] == "delete" {
		_, err = manager.DeleteAll(context.Background(), objects, ssa.DefaultDeleteOptions())
		check(err)
		return
	}

	// The controller undoes what users have changed with kubectl. The name is a prefix.
	options := ssa.DefaultApplyOptions()
	options.Cleanup.FieldManagers = []ssa.FieldManager{
		{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationApply},
		{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationUpdate},
	}
	_, err = manager.ApplyAll(context.Background(), objects, options)
	check(err)
}
